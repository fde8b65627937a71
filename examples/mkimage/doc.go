// Command mkimage packs a statically linked program into a container image archive for `drover image import`. It needs
// neither Docker nor a registry. `make hello-image` uses it to build the image of the examples.
//
// Usage:
//
//	mkimage PROGRAM NAME:TAG ARCHIVE
package main
