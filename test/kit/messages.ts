/** Discovers the API declarations of the client and the in-memory broker, so that a new file is tested automatically. */
import { readdirSync } from "node:fs"
import { join } from "node:path"
import type { Api, Fields } from "../../src/kafka/wire/protocol/schema.ts"
import { projectRoot } from "./paths.ts"

export type AnyApi = Api<Fields, Fields>

const paths = new Map(
  ["src/kafka/wire/messages", "test/kit/embedded/messages"].flatMap((folder) =>
    readdirSync(join(projectRoot, folder))
      .filter((file) => file.endsWith(".ts"))
      .map((file) => [file.slice(0, -3), join(projectRoot, folder, file)] as const)
  )
)

export const messageFiles: ReadonlyArray<string> = [...paths.keys()].sort()

/** Loads the API that a file exports under its own name. */
export const loadApi = async (file: string): Promise<AnyApi> => {
  const path = paths.get(file)
  if (path === undefined) throw new Error(`there is no message file named ${file}`)
  const module = await import(path) as Record<string, AnyApi>
  const api = module[file]
  if (api === undefined) throw new Error(`${path} exports no ${file}`)
  return api
}

export const loadAllApis = (): Promise<ReadonlyArray<AnyApi>> => Promise.all(messageFiles.map(loadApi))

export const versionsOf = (api: AnyApi): ReadonlyArray<number> =>
  Array.from({ length: api.versions.max - api.versions.min + 1 }, (_, i) => api.versions.min + i)
