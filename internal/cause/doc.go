// Package cause defines the codes that accompany messages. Programs decide by the code, and people read the message.
//
// Rows below feature level 5 have no codes, and older agents send none. legacy.go derives their codes from the texts of
// released versions, and is the only file that may do so; internal/arch checks this. Older agents and clients still
// read those texts, so keep sending them for as long as such versions are supported.
package cause
