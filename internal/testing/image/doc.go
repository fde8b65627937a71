// Package image builds small container images from a single static binary, without a registry, for end-to-end tests and
// the demo. The same binary always yields the same digest. Images are built for the host's architecture and have no
// base layers.
package image
