// Package varitem stores arbitrary bytes in the items of a variable, which can only hold text. A binary value is
// encoded, and its item's name says so, so that no text is ever mistaken for an encoding.
package varitem
