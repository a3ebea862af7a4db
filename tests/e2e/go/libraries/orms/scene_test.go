package orms

import (
	"testing"

	"assent/libraries/internal/stage"
)

func TestMain(m *testing.M) {
	stage.AwaitResources()
	m.Run()
}

func TestServersAnswer(t *testing.T) {
	for _, resource := range []string{"bank_a", "bank_m"} {
		if err := stage.OpenDB(t, resource).Ping(); err != nil {
			t.Error(err)
		}
	}
}
