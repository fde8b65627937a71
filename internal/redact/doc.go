// Package redact removes known secrets from text, also where they were quoted, encoded or truncated.
//
// It protects against accidents, such as a program that prints its connection string. Whoever controls the program can
// always encode a secret in another way.
package redact
