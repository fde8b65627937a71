// Package operator implements the `drover operator` and `drover system` commands.
package operator
