// Package varref encodes references to variables, and the values of their items.
//
// A template's reference to a variable, or to a prefix, is the single string that requests, caches and reports carry. A
// reference within the job's namespace is the path. Any other is "@namespace//path", which is not a valid path, so a
// server that does not know the format returns no variable for it.
//
// An item can only hold text. A binary value is therefore encoded, and its item's name says so, so that no text is ever
// mistaken for an encoding.
package varref
