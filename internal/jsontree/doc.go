// Package jsontree converts Go values to the maps, slices and scalars of their JSON, mostly without encoding them.
package jsontree
