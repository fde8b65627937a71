// Package checks probes services: it implements the tcp, http, grpc and script check types. A probe connects to the
// address that it is given and never follows a redirect to another one.
//
// The agent calls Host.Probe. When to probe, and what the results mean for an allocation, is up to package runtime.
package checks
