// Package sizeof measures a JSON text without decoding it. The length of a text says little about the memory that it
// decodes to: three bytes in a list become a whole struct, even if the decoder then rejects them.
package sizeof
