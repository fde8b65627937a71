// Package consul serves a read-only subset of Consul's HTTP API and DNS interface, derived from the cluster's service
// registrations. It runs on every agent, for programs such as Traefik, Prometheus and HAProxy.
//
// At its first request, a Server starts one long poll that keeps a copy of the catalog (sync.go, snapshot.go). It
// serves every request from that copy, also while no server is reachable. Until it has one, it responds with an error,
// because an empty catalog would make proxies drop their routes.
//
// A client's source address and token determine the namespaces that it sees (access.go, tokens.go). Consul has one name
// space, so the names of services are made unique among those that the client sees (view.go).
//
// Indexes follow the Raft index, but each agent assigns its own. A blocking query therefore waits only while the index
// equals the client's.
package consul
