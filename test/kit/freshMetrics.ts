/** Runs before each test file that shares a process, because Effect's default metric registry is global. */
import { Context, Metric } from "effect"

Context.get(Context.empty(), Metric.MetricRegistry).clear()
