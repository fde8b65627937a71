// Package nomad is a compatibility layer for Nomad's API clients. It wraps the regular routes and translates the
// requests and responses whose format cannot suit both Drover and Nomad.
//
// translations.go lists every supported Nomad route by name. Most are passed through or have their response converted:
// paths, headers, blocking queries, filters and pagination are the same in both APIs. The others have a handler that
// sends one or more requests to the regular routes, with the client's credentials, so the layer never decides what a
// caller may do. Routes that only Drover has are passed through too.
//
// The package keeps no state between requests and contains no code from Nomad.
package nomad
