// Package s3test runs an S3 server in memory, on a loopback port. It counts requests and fails on demand.
package s3test
