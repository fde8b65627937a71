// Package gitfetch reads a directory of a Git repository, for the stacks that follow one.
//
// Head and Fetch re-execute the agent's binary, which calls Main. That process runs git as the user nobody, and can
// write only to a private tmpfs. The tmpfs limits the download, holds the credentials, and disappears with the process,
// so nothing reaches the disk. Git reads no configuration of the machine, and runs no hooks, filters or submodules.
//
// The package keeps no state and does not retry. It is safe for concurrent use. Only Linux can fetch.
package gitfetch
