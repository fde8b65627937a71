// Package kubernetes converts Kubernetes manifests to job files. It does no I/O except through Input.Keys, and servers
// store none of its types.
//
// A conversion has four stages:
//
//  1. Files are parsed into YAML nodes, whose size with all aliases expanded is limited (read.go).
//  2. Objects are decoded into the structs of the types_ files (decode.go). The table in fields.txt classifies every
//     field as converted, reported, refused or ignored, and a field without a row is an error.
//  3. Services, routes, policies, budgets and autoscalers are attached to the workloads that they select.
//  4. Each workload is written as one job (job.go).
//
// No stage stops at an error, so that one run reports them all. Messages never contain the value of a Secret.
//
// To convert another field, add it to its struct, change its row in fields.txt, and regenerate the reference page with
// go test ./jobspecs/kubernetes -rewrite.
package kubernetes
