// Package auth decides what a caller may do. The package itself compiles the policies of a token into Rights, the set
// of its permissions. It defines what access levels and capabilities grant, which rule applies to a namespace, and the
// built-in policies. It reads no clock, and Rights are safe for concurrent use. Package state decides whether an ACL
// token has expired.
//
// The subpackages are:
//
//   - trust: the cluster's CA, its members' keys and certificates, invitations, and mutual TLS between agents
//   - identity: signs and verifies the tokens of tasks, which package runtime delivers and renews
//   - sso: verifies the ID tokens of OpenID Connect issuers, and maps their claims to policies
//   - hostaccess: which jobs are privileged, and so need the policy host-access
//   - audit: a server's log of actions and denied requests
//
// The rows are in state/acl*.go and state/trust*.go. The handlers are apiserver/acl*.go, apiserver/sso*.go,
// apiserver/identity.go, apiserver/trust.go and apiserver/audit.go. The commands are in cmd/drover/internal/access, and
// those that rotate the CA in cmd/drover/internal/operator.
//
// A request with a token is authorized as follows:
//
//  1. apiserver/authorize.go finds the token's row by the hash of its secret. A task's token is verified by package
//     identity instead.
//  2. A RightsCache returns the Rights of the token's policies and roles. It compiles them again after a policy, role
//     or token has changed.
//  3. The API server compares them with the capability that the route requires, in the request's namespace.
//  4. Package audit records a denial. It learns of a successful write when the state machine applies the command.
package auth
