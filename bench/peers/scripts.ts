/** Peers that are a file of bench/ as a process. Their topics have one name on each side, so one topic only. */
import { join } from "node:path"
import { projectRoot } from "../../test/kit/paths.ts"
import { BATCH_BYTES, type Shape } from "../shape.ts"
import { type Peer, targetTopic } from "./peer.ts"

/** `last`: the argument behind both clusters and both topics. */
const script = (
  file: string,
  peer: Pick<Peer, "name" | "id" | "rounds" | "takes">,
  last: (shape: Shape) => string | number
): Peer => ({
  ...peer,
  transform: false,
  fresh: true,
  start: (job) => {
    const [topic = ""] = job.topics
    const child = job.session.spawn(process.execPath, [
      join(projectRoot, "bench", file),
      job.source.bootstrap,
      job.target.bootstrap,
      topic,
      targetTopic(job.run, topic),
      String(last(job.shape))
    ])
    return Promise.resolve({
      pid: child.pid,
      running: child.running,
      output: child.output,
      stop: () => child.stop("SIGTERM")
    })
  }
})

/** The plain way with librdkafka. It takes the longest by far, costs the same each time, and no goal rests on it. */
export const recordByRecord = script(
  "recordByRecord.ts",
  { name: "librdkafka, record by record", id: "plain", rounds: 1 },
  ({ codec }) => codec
)

/** The least that a mirror in Node can cost, where batches are large: small ones are better joined, which it does not do. */
export const bareLoop = script(
  "bareLoop.ts",
  {
    name: "Node, a bare loop of Fetch and Produce",
    id: "bare",
    takes: ({ batchBytes, topics }) => topics === 1 && batchBytes === BATCH_BYTES
  },
  ({ partitions }) => partitions
)
