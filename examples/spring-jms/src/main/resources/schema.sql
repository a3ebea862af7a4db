CREATE TABLE IF NOT EXISTS ordered_items (item varchar(100) NOT NULL CHECK (item <> 'unicorn'));
