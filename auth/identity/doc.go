// Package identity signs and verifies workload identities: JSON Web Tokens that name a task, with Nomad's claims.
//
// The signing keys are rows of the cluster's state. The package does not decide who may obtain a token or what a token
// permits, and it does not read the clock.
package identity
