// Package arch tests the structure of the repository: the direction of imports, size limits, code style, and the links,
// length and wording of the manual.
package arch
