// Package operator implements `drover operator`, `drover alert` and `drover system`.
package operator
