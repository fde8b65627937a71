// Package aclrule decides which rule of an ACL policy applies to a name or a variable, by Drover's precedence or by
// Nomad's. The API and the templates of tasks share it, so that a policy means the same to both.
package aclrule
