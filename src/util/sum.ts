export const sum = (numbers: ReadonlyArray<number>): number => numbers.reduce((total, number) => total + number, 0)

export const sumBy = <A>(items: Iterable<A>, count: (item: A) => number): number => sum([...items].map(count))
