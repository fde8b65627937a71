// Package subprocess confines the helper processes that handle untrusted content: downloads of artifacts, fetches of Git
// repositories, and applies of the fetched files.
//
// A helper is the agent's own binary. It starts as root in a private mount namespace, arranges its mounts, and then
// drops its privileges. The package is empty on systems other than Linux.
package subprocess
