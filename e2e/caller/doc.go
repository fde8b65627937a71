// Package caller sends continuous traffic to a service and counts the outcomes. The demo and the end-to-end tests use
// it to show that clients do not notice a deployment or a drain, and the benchmarks to measure latency.
package caller
