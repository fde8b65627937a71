// Package versionmix groups a cluster's agents by version, and derives the warning about a lasting mix of versions.
// Its functions are pure.
package versionmix
