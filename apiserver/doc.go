// Package apiserver serves the HTTP API defined in package api. It runs on every agent.
//
// The package implements the route handlers, authorization, forwarding between agents, blocking queries and the views
// computed from stored rows. A handler's file starts with the name of its resource. It leaves the rules of a subject to
// that subject's folder. Backend lists what it needs from a running agent, such as the state, the Raft log and the
// scheduler's queries: an interface for each larger subject, and many single functions and values.
//
//	nomad                translates the requests and responses of Nomad's clients
//	consul               serves a read-only subset of Consul's HTTP API and DNS interface
//	consul/catalog       derives its rows on the servers
//	consul/consulports   opens its ports
//	internal/evaluation  derives Nomad's evaluations from jobs
//	internal/listing     filters, sorts and paginates lists
//	internal/openapi     generates the OpenAPI document
//	internal/overload    limits concurrent work and the memory for bodies, and caches responses
//
// A request passes through handle (server.go), which checks its parameters, and dispatch (dispatch.go), which
// authorizes it, reads its body and chooses its target (targets.go). The handler of a read gets a snapshot, after the
// wait of a blocking query (blocking.go). That of a write proposes a command, which admission.go checks first.
//
// Any agent accepts any request. It either serves the request or forwards it, once, to the leader or to the node of the
// allocation. An agent that cannot serve a forwarded request names the correct target, which the first agent then
// tries.
//
// Only servers authorize requests (see authorize.go). Workers forward a request together with its credentials.
//
// There are four listeners. On the user listener, callers send an ACL token or a workload identity, and on the sockets
// of tasks they must. On the agent's Unix socket, root needs no token. On the peer listener, the caller is an agent
// that sends its node ID and has checked the requests that it forwards.
//
// A Server is safe for concurrent use. As in net/http, each request is handled in its own goroutine.
//
// # Adding a route
//
//  1. Declare the route, its types and its client method as in api/nodepools.go. List a new resource in Routes in
//     api/route.go. Describe a new query parameter in internal/openapi/parameters.go.
//  2. Write the handler as in nodepools.go. List a new resource in routes in handler.go.
//  3. If the route writes, declare in admission.go how the limits of namespaces apply to it. Add the object of its
//     audit entry to audit_routes_test.go. A PUT that changes nothing is exempt there and in isUserWrite.
//  4. If the handler needs more than the state, extend Backend. Set the new field in agent/backend.go, and to a fake in
//     cluster_test.go.
//  5. A route between agents sets Route.Peer. If its body names the sender, add the type to senderOf in peer_rules.go.
//     Add a request to attacks in agent/agenttest/worker_key_test.go.
//  6. If the route has an ID or a body, add a fixture as in nodepools_test.go. A user's read with a body also needs an
//     entry in bodies in agent/agenttest/namespace_isolation_test.go.
//  7. Run go test ./apiserver -run RoutesPage -rewrite.
//
// The OpenAPI document and the web UI's types derive from the route table.
package apiserver
