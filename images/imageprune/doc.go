// Package imageprune finds the imported images that `drover image prune` removes. Its functions are pure.
package imageprune
