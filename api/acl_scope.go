package api

import "strings"

// ScopedPolicy returns the name of a built-in policy that is limited to one namespace: "developer@shop".
func ScopedPolicy(policy, namespace string) string { return policy + "@" + namespace }

// PolicyScope returns the namespace that a policy's name limits it to, or "".
func PolicyScope(name string) string {
	_, namespace, _ := strings.Cut(name, "@")
	return namespace
}
