// Package subprocess runs a helper program with a given input, and collects its output in bounded memory.
//
// On Linux, Sandbox also confines the helpers that handle untrusted content, such as downloads and Git repositories.
// Such a helper is the caller's own binary. It starts as root in a private mount namespace, arranges its mounts, and
// then drops its privileges.
package subprocess
