// Package hcltext decodes and parses hand-written HCL files. It accepts the encodings of package textfile, any line
// endings, and quoted names. When a file is not HCL, it reports what kind of file it is, because "invalid expression"
// does not help a user who passed a Compose file.
//
// The package handles only encoding and syntax; its callers interpret the contents. Any package may import it. To
// recognize another program's file format, add it to kinds.go.
package hcltext
