// Package ent is generated before each run of the tests.
package ent

//go:generate go tool ent generate ./schema
