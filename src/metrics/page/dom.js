/** DOM helpers. They update elements in place, which preserves focus, scroll position and selection. */

const SVG = "http://www.w3.org/2000/svg"

/**
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Readonly<Record<string, string>>} [attributes]
 * @param {ReadonlyArray<Node | string>} [children]
 * @returns {HTMLElementTagNameMap[Tag]}
 */
export const element = (tag, attributes = {}, children = []) => {
  const made = document.createElement(tag)
  for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, value)
  made.append(...children)
  return made
}

/**
 * @template {keyof SVGElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Readonly<Record<string, string | number>>} [attributes]
 * @param {string} [text]
 * @returns {SVGElementTagNameMap[Tag]}
 */
export const svg = (tag, attributes = {}, text) => {
  const made = document.createElementNS(SVG, tag)
  for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, String(value))
  if (text !== undefined) made.textContent = text
  return made
}

/**
 * @param {Element} at
 * @param {string} text
 */
export const setText = (at, text) => {
  if (at.textContent !== text) at.textContent = text
}

/**
 * @param {Element} at
 * @param {string} name
 * @param {string} value
 */
export const setAttribute = (at, name, value) => {
  if (at.getAttribute(name) !== value) at.setAttribute(name, value)
}

/**
 * Makes `wanted` the children of `parent`, moving only those that are out of position.
 * @param {Element} parent
 * @param {ReadonlyArray<Element>} wanted
 */
export const setChildren = (parent, wanted) => {
  const focused = /** @type {HTMLElement | SVGElement | null} */ (document.activeElement)
  for (const child of [...parent.children]) if (!wanted.includes(child)) child.remove()
  wanted.forEach((child, n) => {
    if (parent.children[n] !== child) parent.insertBefore(child, parent.children[n] ?? null)
  })
  // An element loses the focus when it moves.
  if (focused !== document.activeElement) focused?.focus({ preventScroll: true })
}

/**
 * Skips `draw` for an unchanged value, because replacing elements would reset the selection of a user who is copying a command.
 * @template Value
 * @param {(value: Value) => void} draw
 * @returns {(value: Value) => void}
 */
export const whenChanged = (draw) => {
  let drawn = ""
  return (value) => {
    const current = JSON.stringify(value)
    if (current !== drawn) draw(value)
    drawn = current
  }
}

/**
 * Returns the element with this id in index.html.
 * @param {string} id
 * @returns {HTMLElement}
 */
export const byId = (id) => {
  const found = document.getElementById(id)
  if (found === null) throw new Error(`index.html has no #${id}`)
  return found
}
