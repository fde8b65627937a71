// Package cause defines the codes that accompany messages. Programs decide by the code, and people read the message.
//
// Rows that were stored below feature level 5 have no codes. legacy.go derives their codes from the texts of released
// versions, and is the only file that may do so; internal/arch checks this.
package cause
