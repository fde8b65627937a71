// Package image implements `drover image`, which imports, lists and prunes the images that the cluster stores, and
// `drover registry`, which manages the logins for private registries. It also imports the images of package builder.
package image
