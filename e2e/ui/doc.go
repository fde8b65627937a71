// Command ui runs a cluster for testing and developing the web UI: agents with scripted tasks (package runtime/fake) on
// loopback ports. The cluster is secure unless --open is given.
//
// The command prints one line per agent, such as "n1 http://127.0.0.1:13001", and then "ready" and a management token.
// It reads commands from standard input: "stop n2" stops an agent as if its process had died, and "start n2" restarts
// it. "join n4 ADDRESS TOKEN" adds an agent with an invitation. At the end of the input it stops all agents.
//
// With --containers, tasks of the containerd driver run as scripts too, every image exists, and "push IMAGE" moves a
// tag. Stacks can follow Git if the program runs as root, in the same directory as the drover binary.
//
//	make build && (cd ui && node build.mjs --watch) & go run ./e2e/ui --files ui/dist
package main
