// Package sizeof estimates how much memory data takes: Value measures a decoded value, and JSON a text without decoding
// it.
//
// The length of a text says little about the memory that it decodes to: three bytes in a list become a whole struct,
// even if the decoder then rejects them.
package sizeof
