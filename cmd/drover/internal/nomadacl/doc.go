// Package nomadacl describes what an ACL policy allows in Drover that the same rules do not allow in Nomad.
// TestImportedPolicies in e2e/peers compares these descriptions with a real Nomad.
package nomadacl
