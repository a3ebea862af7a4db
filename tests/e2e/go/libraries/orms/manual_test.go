package orms

import (
	"context"
	"os"
	"strings"
	"testing"

	"gorm.io/gorm"

	"assent"
	"assent/libraries/internal/stage"
)

func TestManualShowsTestedCode(t *testing.T) {
	read := func(path string) string { return string(must(os.ReadFile(path))) }
	tested := read("libraries_test.go") + read("manual_test.go")
	for _, block := range stage.ReadGuideBlocks(t, "Frameworks and ORMs") {
		for line := range strings.Lines(block) {
			if code, _, _ := strings.Cut(line, "//"); !strings.Contains(tested, strings.TrimSpace(code)) {
				t.Errorf("no test runs this line of docs/guide/go.md: %s", line)
			}
		}
	}
}

func TestManualGORM(t *testing.T) {
	s, pool := newScene(t, libraries[0], "bank_a"), stage.OpenDB(t, "bank_a")
	ctx, client := background, s.client

	orders := assent.Open("bank_a", pool)
	db := openGORM(orders, false).(gormStore).db
	err := client.Do(ctx, func(ctx context.Context) error {
		return db.WithContext(ctx).Transaction(func(tx *gorm.DB) error {
			return tx.Create(&Account{ID: 101}).Error
		})
	})
	s.is(err, nil)
	s.expect(0, 101)
}

func TestSetLocalEndsWithTheTransactionOfTheLibrary(t *testing.T) {
	s := newScene(t, libraries[0], "bank_a")
	setting := func(ctx context.Context) (value string) {
		s.is(s.db.(gormStore).db.WithContext(ctx).Raw("SHOW lock_timeout").Scan(&value).Error, nil)
		return value
	}
	s.is(s.do(func(ctx context.Context) error {
		s.is(s.db.transaction(ctx, nil, func(tx store) error { return tx.(gormStore).db.Exec("SET LOCAL lock_timeout = '7s'").Error }), nil)
		s.equal(setting(ctx), "0")
		return nil
	}), nil)
	s.equal(setting(background), "0")
}
