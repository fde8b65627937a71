// Package nomad is a compatibility layer for Nomad's API clients. It wraps the regular routes and translates the
// responses whose format cannot suit both Drover and Nomad.
//
// Translations are listed by route name. A route without one is passed through: paths, parameters, headers, blocking
// queries, filters and pagination are the same in both APIs. Package api/server accepts the additional options of
// Nomad's clients on every listener.
//
// The package handles no request itself, keeps no state and contains no code from Nomad.
package nomad
