// Package arch tests the structure of the repository: allowed imports, size limits, code style, and the links, length
// and wording of the manual.
package arch
