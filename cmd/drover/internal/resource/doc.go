// Package resource implements the commands for cluster resources other than jobs, nodes and volumes: image, ingress,
// namespace, quota, service and var.
package resource
