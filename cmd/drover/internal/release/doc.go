// Package release reads the Linux binaries and packages of a Drover release, and verifies them.
//
// A release is a directory or an HTTP URL with the file SHA256SUMS, and with files named
// drover_VERSION_linux_ARCH.tar.gz, .deb and .rpm. A single archive or binary counts as a release with one file.
//
// Errors and names never contain the credentials or the query of a URL.
package release
