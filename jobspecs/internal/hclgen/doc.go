// Package hclgen writes HCL as a person would, for the converters of Compose files and Kubernetes manifests. It also
// holds what they print alongside a job: notes, and the settings that nodes need. Their tables of fields
// have a common format, which field_table.go describes and reads.
package hclgen
