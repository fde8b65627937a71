// Package store reads and writes the objects at a backup location: an S3-compatible bucket, or a directory.
//
// It uses only the credentials that it is given, and sends requests only when it is called. It never creates a bucket
// or the directory of a location, which may be a file system that is not mounted. A Store is safe for concurrent use.
package store
