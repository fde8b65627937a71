// Package hostports finds the programs that listen on the machine's ports, and remembers on disk which ports belong to
// other programs than Drover.
//
// A port that is free now may belong to a web server that is restarting, or that starts later during boot. The node
// therefore asks a Registry before its ingress or an allocation gets a port. Only an operator ends a reservation.
// The Registry also remembers the ports that Drover had first (owned.go), which are never reserved.
//
// The package reads /proc, and never binds a port, which could make the owner's start fail. Any package may import it.
// A Registry is safe for concurrent use.
package hostports
