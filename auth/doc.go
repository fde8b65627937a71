// Package auth compiles the policies of a token into Rights, the set of its permissions.
//
// It defines what a policy's access levels and capabilities grant, which rule applies to a namespace or variable, the
// built-in policies, and a cache of compiled rights (Book). It does not authenticate requests or read clocks, and apart
// from internal helpers it imports only api and state.
//
// Rights are safe for concurrent use.
package auth
