// Package stack implements `drover stack`, which shows, reverts and deletes stacks, and makes them follow Git.
package stack
