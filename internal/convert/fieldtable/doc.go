// Package fieldtable reads the tables that say what a converter does with each field of its input, and formats them
// for the reference pages.
//
// A table has sections, which start with a [name], and rows of this form:
//
//	fields | treatment | text | remedy
//
// A field is NAME, NAME! if it is required, or NAME=A,B with a list of values. A line that starts with two spaces
// continues the previous one, and one that starts with # is a comment.
package fieldtable
