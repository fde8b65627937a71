// Package resource implements the commands for cluster resources other than jobs and nodes: image, ingress, namespace,
// quota, service, var and volume.
package resource
