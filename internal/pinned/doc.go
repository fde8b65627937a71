// Package pinned lets a TLS client tell an agent that it trusts the cluster's CA. The agent then presents the
// certificate that the cluster has signed, also under a host name for which it has an ACME certificate.
package pinned
