// Package service implements `drover service`, and explains services for `drover why`.
package service
