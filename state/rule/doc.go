// Package rule parses Traefik's routing rules and finds the rule that matches a request:
//
//	Host(`shop.example.com`) && (PathPrefix(`/api`) || Method(`POST`))
//
// It accepts the syntax of both Traefik 3 and Traefik 2, and distinguishes them by how a matcher is written. In Traefik
// 2, several values mean "any of these", and {name:regexp} in a host or path matches the expression.
//
// Paths are matched as they appear in the request. If the backends resolve paths such as /a/../b, the caller must
// normalize them first, or a rule that protects /b can be bypassed.
//
// IsLocalHost and IsExampleHost recognize the hosts for which no public certificate authority issues certificates.
//
// Any package may import this one. It does not assign priorities or decide how a request is handled. New matchers
// belong in matchers.go.
package rule
