// Package gitapply runs `drover apply` once on files from a Git repository, as a confined child of the agent.
//
// Those files can read any file and environment variable of the process that evaluates them. The child therefore runs
// as the user nobody, in a root directory that holds only the files and the API's socket, without a network, other
// processes or an environment. Its token, age identity and variables arrive through a pipe, and stay in its memory.
//
// Run is the agent's side. The child calls Serve with the function that applies, which belongs to the CLI. Only Linux
// has these two.
package gitapply
