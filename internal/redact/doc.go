// Package redact removes known secrets from text, even if they were quoted, encoded or truncated.
//
// It protects against accidents, such as a program that prints its connection string. It cannot stop a malicious
// program, which can always encode a secret in another way.
package redact
