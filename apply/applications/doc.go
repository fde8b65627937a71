// Package applications groups jobs into applications and derives their views, which package appview defines.
//
// It reads only a snapshot. States come from the standings and conditions of jobs, so that they agree with the
// cluster's health. Package apiserver checks permissions, and adds the routes.
package applications
