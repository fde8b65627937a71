// Package images reads image archives into a content store, walks and verifies the blobs of an image, and records which
// blobs a registry has delivered. It works on a content store and does not depend on the driver. It also classifies the
// errors of requests to containerd, for itself and for the driver.
package images
