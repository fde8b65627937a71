// Package platform decides which nodes can run an image, from the platforms that a job has recorded for it.
//
// Whatever is unknown restricts nothing: an image without recorded platforms runs on every node, and a node without an
// architecture runs every image. The functions are pure.
package platform
