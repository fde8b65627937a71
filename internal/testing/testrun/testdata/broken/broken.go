// Package broken does not compile.
package broken

const _ = undefined
