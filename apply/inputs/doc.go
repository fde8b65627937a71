// Package inputs keeps what a Compose project was made of, so that absence is not an edit.
//
// A release records its inputs: variables, env files, secrets and override files. Their values are in cluster variables
// that never change. [Load] reads them, and [Kept.Masked] gives them to a client with a reference for each secret.
// [Kept.Merge] compares them with those of the next apply, and refuses what only one checkout has changed outside Git.
// [Kept.Resolve] replaces the references, and a [Store] chooses the variables for the results.
//
// The package does no I/O. The caller passes a [Reader] that decrypts variables.
package inputs
