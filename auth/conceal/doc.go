// Package conceal removes what may be a password from the jobs of Compose projects and of `drover deploy`, for
// readers without api.CapReadPasswords.
//
// A Compose file has passwords in its environment, commands, health checks, labels and inline files, under any name.
// So the package guesses no names. It replaces each free-form value by api.Hidden, and keeps the structure: the names
// of variables, images, ports, resources and hosts. Nothing is stored differently, so the rule covers every version of
// a job, and restarts none.
//
// [Reader.Value] finds the jobs, services and routes in any response. Package apiserver passes all responses, list
// items and events through it, and refuses a job that contains api.Hidden. Differences between versions must be
// computed by [Diff], because their lines no longer say which job they are from.
//
// No function changes its arguments.
package conceal
