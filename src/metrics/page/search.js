/** The search of the page's tables. It uses no DOM. */

/**
 * Keeps the items whose texts contain every word of the query, in any case. Those with a text that equals a word come first, so that
 * "shop-1" is not buried under "shop-10" to "shop-199".
 * @template Item
 * @param {ReadonlyArray<Item>} items
 * @param {string} query
 * @param {(item: Item) => ReadonlyArray<string>} listTexts
 */
export const search = (items, query, listTexts) => {
  const words = query.toLowerCase().match(/\S+/g)
  if (words === null) return items
  const found = items.flatMap((item) => {
    const texts = listTexts(item).map((text) => text.toLowerCase())
    const isMatch = words.every((word) => texts.some((text) => text.includes(word)))
    return isMatch ? [{ item, exact: words.filter((word) => texts.includes(word)).length }] : []
  })
  return found.sort((a, b) => b.exact - a.exact).map(({ item }) => item)
}
