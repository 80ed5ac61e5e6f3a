/**
 * Starts the drill and the simulation before the other files of their project. On a fresh clone, vitest knows no durations and
 * starts the smallest files last. Theirs are small but take minutes, so the run would end with one core idle.
 */
import { relative } from "node:path"
import { BaseSequencer, type TestSpecification } from "vitest/node"

const SLOW_FOLDERS = ["test/drill/", "test/simulation/"]

const isSlow = ({ moduleId, project }: TestSpecification): boolean =>
  SLOW_FOLDERS.some((folder) => relative(project.config.root, moduleId).startsWith(folder))

export class SlowFirstSequencer extends BaseSequencer {
  override async sort(files: Array<TestSpecification>): Promise<Array<TestSpecification>> {
    // A project's files stay together, so that they can share processes.
    const byProject = Map.groupBy(await super.sort(files), ({ project }) => project)
    return [...byProject.values()].flatMap((own) => [...own.filter(isSlow), ...own.filter((file) => !isSlow(file))])
  }
}
