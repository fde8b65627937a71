// Command ui is the cluster that the tests of the web UI look at, and whoever develops it: agents with scripted tasks
// (package runtime/fake) on loopback ports. The cluster is secure unless --open is given. The command prints an agent a
// line, "n1 http://127.0.0.1:13001", then "ready" and a management token, and obeys lines on its standard input: "stop
// n2" ends an agent as a lost process would, "start n2" starts it again, and the end of the input ends everything.
//
//	make build && (cd ui && node build.mjs --watch) & go run ./e2e/ui --files ui/dist
package main
