// Package namespace implements `drover namespace` and `drover quota`, and parses the files that they apply.
package namespace
