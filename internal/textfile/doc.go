// Package textfile decodes the text files that users write. It accepts UTF-8, and UTF-16 with a byte order mark. It
// never guesses an encoding, and leaves line endings to each format.
package textfile
