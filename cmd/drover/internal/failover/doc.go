// Package failover provides an HTTP transport for the API client that fails over between the servers of a cluster.
//
// Before the first request, the transport probes the servers, starting with the preferred one, and selects a server
// that is in contact with the leader. It selects again when a request fails, or when a request stalls and its server
// fails a probe that another server passes. A slow server is never abandoned for a dead one.
//
// A request is retried only if it was never sent, if the server responded that it had no effect, or if it is
// idempotent: a read, or a write that the cluster deduplicates by request ID.
//
// Probes carry no token. The package stores nothing on disk and does not verify certificates; the caller is responsible
// for both.
package failover
