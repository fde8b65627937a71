// Package wording finds what a user most likely refers to: the objects with a name or an ID prefix, or the known name
// for a "did you mean" suggestion. It has no dependencies, so any package may import it.
package wording
