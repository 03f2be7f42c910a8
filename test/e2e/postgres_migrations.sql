-- The SQL of Active Record 6.1 and Django 5.2 for everyday migrations. Statements without quoted names stand for the
-- application's writes and its own SQL. Each line is sent separately, and an empty one ends a migration.

-- Rails: create_table
BEGIN;
CREATE TABLE "users" ("id" bigserial primary key, "name" character varying(40), "email" character varying, "visits" integer DEFAULT 0, "age" integer, "born" date, "balance" decimal(8,2), "settings" json, "legacy" character varying, "created_at" timestamp(6) NOT NULL, "updated_at" timestamp(6) NOT NULL);
COMMIT;
INSERT INTO users (name, email, age, born, balance, settings, legacy, created_at, updated_at) SELECT 'user ' || i, i || '@example.com', i % 90, date '1980-01-01' + i, i / 4.0, json_build_object('n', i), 'old', now(), now() FROM generate_series(1, 300) i;

-- Rails: create_table that stays empty
BEGIN;
CREATE TABLE "posts" ("id" serial NOT NULL PRIMARY KEY, "user_id" bigint, "title" character varying, "body" text);
CREATE INDEX "index_posts_on_user_id" ON "posts" ("user_id");
COMMIT;

-- Rails: add_column to an empty table
BEGIN;
ALTER TABLE "posts" ADD "state" integer;
COMMIT;
INSERT INTO posts (user_id, title, body, state) SELECT i, 'title ' || i, (SELECT string_agg(md5(i || '/' || j), '') FROM generate_series(1, 200) j), i % 3 FROM generate_series(1, 20) i;

-- Rails: add_column without a later write
BEGIN;
ALTER TABLE "posts" ADD "summary" text;
COMMIT;

-- Rails: add_column with a default
BEGIN;
ALTER TABLE "users" ADD "admin" boolean DEFAULT FALSE NOT NULL;
COMMIT;
UPDATE users SET admin = true WHERE id = 1;

-- Rails: add_column with a volatile default
BEGIN;
ALTER TABLE "pgbench_accounts" ADD "token" uuid DEFAULT gen_random_uuid() NOT NULL;
COMMIT;

-- Rails: add_column of an array and of jsonb
BEGIN;
ALTER TABLE "users" ADD "tags" character varying[] DEFAULT '{}';
ALTER TABLE "users" ADD "profile" jsonb DEFAULT '{}';
COMMIT;
UPDATE users SET tags = '{a,"b c"}', profile = '{"x": [1]}' WHERE id = 2;

-- Rails: add_column of a plain decimal, inet and interval
BEGIN;
ALTER TABLE "users" ADD "rate" decimal;
ALTER TABLE "users" ADD "ip" inet;
ALTER TABLE "users" ADD "trial" interval;
COMMIT;
UPDATE users SET rate = 1.25, ip = '10.0.0.1', trial = '30 days' WHERE id < 9;

-- Rails: add_timestamps
BEGIN;
ALTER TABLE "posts" ADD "created_at" timestamp(6) DEFAULT now() NOT NULL;
ALTER TABLE "posts" ADD "updated_at" timestamp(6) DEFAULT now() NOT NULL;
COMMIT;

-- Rails: add_index concurrently
CREATE INDEX CONCURRENTLY "index_users_on_email" ON "users" ("email");

-- Rails: rename_column
BEGIN;
ALTER TABLE "users" RENAME COLUMN "name" TO "full_name";
COMMIT;
UPDATE users SET full_name = 'renamed' WHERE id = 3;

-- Rails: remove_column
BEGIN;
ALTER TABLE "users" DROP COLUMN "legacy";
COMMIT;

-- Rails: add_column with the name of a removed one
BEGIN;
ALTER TABLE "users" ADD "legacy" integer;
COMMIT;
UPDATE users SET legacy = 7 WHERE id = 4;

-- Rails: change_column from string to text
BEGIN;
ALTER TABLE "users" ALTER COLUMN "full_name" TYPE text;
COMMIT;
UPDATE users SET full_name = repeat('long ', 30) WHERE id = 5;

-- Rails: change_column of the key to bigint
BEGIN;
ALTER TABLE "posts" ALTER COLUMN "id" TYPE bigint;
COMMIT;
UPDATE posts SET id = 5000000000 WHERE id = 1;

-- Rails: change_column to a wider decimal
BEGIN;
ALTER TABLE "users" ALTER COLUMN "balance" TYPE decimal(12,4);
COMMIT;
UPDATE users SET balance = 1.2345 WHERE id = 6;

-- Rails: change_column from date to datetime
BEGIN;
ALTER TABLE "users" ALTER COLUMN "born" TYPE timestamp;
COMMIT;
UPDATE users SET born = born + interval '90 minutes' WHERE id = 7;

-- Rails: change_column to timestamptz
BEGIN;
ALTER TABLE "users" ALTER COLUMN "created_at" TYPE timestamptz;
COMMIT;
UPDATE users SET created_at = now() WHERE id = 8;

-- Rails: change_column from json to jsonb
BEGIN;
ALTER TABLE "users" ALTER COLUMN "settings" TYPE jsonb USING settings::jsonb;
COMMIT;

-- Rails: change_column_default and change_column_null
BEGIN;
ALTER TABLE "posts" ALTER COLUMN "summary" SET DEFAULT 'none';
UPDATE "posts" SET "summary"='none' WHERE "summary" IS NULL;
ALTER TABLE "posts" ALTER COLUMN "summary" SET NOT NULL;
COMMIT;

-- Rails: change_column from integer to an enum
BEGIN;
CREATE TYPE post_state AS ENUM ('draft', 'live', 'gone');
ALTER TABLE "posts" ALTER COLUMN "state" TYPE post_state USING (enum_range(NULL::post_state))[state + 1];
COMMIT;

-- Rails: rename a value of an enum
BEGIN;
ALTER TYPE post_state RENAME VALUE 'live' TO 'published';
COMMIT;

-- Rails: replace a column with a backfilled one
BEGIN;
ALTER TABLE "users" ADD "age_new" float;
UPDATE users SET age_new = age + 0.5;
ALTER TABLE "users" DROP COLUMN "age";
ALTER TABLE "users" RENAME COLUMN "age_new" TO "age";
COMMIT;

-- Rails: create_join_table, and add its key later
BEGIN;
CREATE TABLE "posts_users" ("post_id" bigint NOT NULL, "user_id" bigint NOT NULL);
INSERT INTO posts_users SELECT id, user_id FROM posts;
COMMIT;
ALTER TABLE posts_users ADD PRIMARY KEY (post_id, user_id);

-- Rails: rename_table
BEGIN;
ALTER TABLE "posts" RENAME TO "articles";
ALTER INDEX "posts_pkey" RENAME TO "articles_pkey";
ALTER TABLE "public"."posts_id_seq" RENAME TO "articles_id_seq";
ALTER INDEX "index_posts_on_user_id" RENAME TO "index_articles_on_user_id";
COMMIT;
UPDATE articles SET title = 'moved' WHERE id = 2;

-- Rails: add a column to the primary key
BEGIN;
ALTER TABLE articles DROP CONSTRAINT articles_pkey, ADD PRIMARY KEY (id, user_id);
COMMIT;
INSERT INTO articles (id, user_id, title) VALUES (2, 99, 'same id');

-- Rails: create_table with force and a uuid key
BEGIN;
DROP TABLE IF EXISTS "posts_users" CASCADE;
CREATE TABLE "posts_users" ("id" uuid DEFAULT gen_random_uuid() NOT NULL PRIMARY KEY, "role" character varying);
COMMIT;
INSERT INTO posts_users (role) VALUES ('editor');

-- Rails: drop_table
BEGIN;
DROP TABLE "posts_users";
COMMIT;

-- Django: CreateModel
BEGIN;
CREATE TABLE "shop_order" ("id" integer NOT NULL PRIMARY KEY GENERATED BY DEFAULT AS IDENTITY, "code" integer NOT NULL, "total" integer NOT NULL, "placedAt" timestamp with time zone NOT NULL, "note" varchar(10) NULL);
CREATE TABLE "shop_tag" ("id" integer NOT NULL PRIMARY KEY GENERATED BY DEFAULT AS IDENTITY, "label" varchar(10) NOT NULL);
COMMIT;
INSERT INTO shop_order (code, total, "placedAt", note) SELECT i, i * 3, now(), CASE WHEN i % 2 = 0 THEN 'note' END FROM generate_series(1, 100) i; INSERT INTO shop_tag (label) VALUES ('1'), ('20');

-- Django: AddField with a default
BEGIN;
ALTER TABLE "shop_order" ADD COLUMN "status" varchar(10) DEFAULT 'new' NOT NULL;
ALTER TABLE "shop_order" ALTER COLUMN "status" DROP DEFAULT;
COMMIT;
UPDATE shop_order SET status = 'paid' WHERE id < 5;

-- Django: AddField of a ForeignKey
BEGIN;
ALTER TABLE "shop_order" ADD COLUMN "main_tag_id" integer NULL CONSTRAINT "shop_order_main_tag_id_acab100e_fk_shop_tag_id" REFERENCES "shop_tag"("id") DEFERRABLE INITIALLY DEFERRED; SET CONSTRAINTS "shop_order_main_tag_id_acab100e_fk_shop_tag_id" IMMEDIATE;
CREATE INDEX "shop_order_main_tag_id_acab100e" ON "shop_order" ("main_tag_id");
COMMIT;
UPDATE shop_order SET main_tag_id = 1 WHERE id < 9;

-- Django: AddField of a ManyToManyField
BEGIN;
CREATE TABLE "shop_order_tags" ("id" bigint NOT NULL PRIMARY KEY GENERATED BY DEFAULT AS IDENTITY, "order_id" integer NOT NULL, "tag_id" integer NOT NULL);
ALTER TABLE "shop_order_tags" ADD CONSTRAINT "shop_order_tags_order_id_tag_id_2fbdacc8_uniq" UNIQUE ("order_id", "tag_id");
ALTER TABLE "shop_order_tags" ADD CONSTRAINT "shop_order_tags_order_id_5bb25cfa_fk_shop_order_id" FOREIGN KEY ("order_id") REFERENCES "shop_order" ("id") DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE "shop_order_tags" ADD CONSTRAINT "shop_order_tags_tag_id_9a3f0a99_fk_shop_tag_id" FOREIGN KEY ("tag_id") REFERENCES "shop_tag" ("id") DEFERRABLE INITIALLY DEFERRED;
CREATE INDEX "shop_order_tags_order_id_5bb25cfa" ON "shop_order_tags" ("order_id");
CREATE INDEX "shop_order_tags_tag_id_9a3f0a99" ON "shop_order_tags" ("tag_id");
COMMIT;
INSERT INTO shop_order_tags (order_id, tag_id) VALUES (1, 1), (1, 2);

-- Django: AlterField to a longer CharField that is not null
BEGIN;
ALTER TABLE "shop_order" ALTER COLUMN "note" TYPE varchar(80), ALTER COLUMN "note" SET DEFAULT '';
UPDATE "shop_order" SET "note" = '' WHERE "note" IS NULL; SET CONSTRAINTS ALL IMMEDIATE;
ALTER TABLE "shop_order" ALTER COLUMN "note" SET NOT NULL;
ALTER TABLE "shop_order" ALTER COLUMN "note" DROP DEFAULT;
COMMIT;
UPDATE shop_order SET note = repeat('n', 80) WHERE id = 1;

-- Django: AlterField from IntegerField to DecimalField
BEGIN;
ALTER TABLE "shop_order" ALTER COLUMN "total" TYPE numeric(10, 2) USING "total"::numeric(10, 2);
COMMIT;
UPDATE shop_order SET total = 1.5 WHERE id = 2;

-- Django: AlterField from IntegerField to CharField
BEGIN;
ALTER TABLE "shop_order" ALTER COLUMN "code" TYPE varchar(12) USING "code"::varchar(12);
COMMIT;
UPDATE shop_order SET code = 'A7' WHERE id = 3;

-- Django: AlterField from CharField to IntegerField
BEGIN;
ALTER TABLE "shop_tag" ALTER COLUMN "label" TYPE integer USING "label"::integer;
COMMIT;

-- Django: AlterField to BigAutoField
BEGIN;
SET CONSTRAINTS "shop_order_main_tag_id_acab100e_fk_shop_tag_id" IMMEDIATE; ALTER TABLE "shop_order" DROP CONSTRAINT "shop_order_main_tag_id_acab100e_fk_shop_tag_id";
SET CONSTRAINTS "shop_order_tags_tag_id_9a3f0a99_fk_shop_tag_id" IMMEDIATE; ALTER TABLE "shop_order_tags" DROP CONSTRAINT "shop_order_tags_tag_id_9a3f0a99_fk_shop_tag_id";
ALTER TABLE "shop_tag" ALTER COLUMN "id" TYPE bigint USING "id"::bigint;
ALTER SEQUENCE IF EXISTS "shop_tag_id_seq" AS bigint;
ALTER TABLE "shop_order" ALTER COLUMN "main_tag_id" TYPE bigint USING "main_tag_id"::bigint;
ALTER TABLE "shop_order_tags" ALTER COLUMN "tag_id" TYPE bigint USING "tag_id"::bigint;
ALTER TABLE "shop_order" ADD CONSTRAINT "shop_order_main_tag_id_acab100e_fk" FOREIGN KEY ("main_tag_id") REFERENCES "shop_tag" ("id") DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE "shop_order_tags" ADD CONSTRAINT "shop_order_tags_tag_id_9a3f0a99_fk" FOREIGN KEY ("tag_id") REFERENCES "shop_tag" ("id") DEFERRABLE INITIALLY DEFERRED;
COMMIT;
INSERT INTO shop_tag VALUES (6000000000, 3); UPDATE shop_order SET main_tag_id = 6000000000 WHERE id = 4;

-- Django: AddField, RunSQL and RenameField in one migration
BEGIN;
ALTER TABLE "shop_order" ADD COLUMN "gift" boolean DEFAULT false NOT NULL;
ALTER TABLE "shop_order" ALTER COLUMN "gift" DROP DEFAULT;
UPDATE shop_order SET gift = true WHERE id > 90;
ALTER TABLE "shop_order" RENAME COLUMN "gift" TO "is_gift";
COMMIT;

-- Django: RenameField of the primary key
BEGIN;
ALTER TABLE "shop_order" RENAME COLUMN "id" TO "number";
COMMIT;
DELETE FROM shop_order WHERE number = 50;

-- Django: AlterUniqueTogether
BEGIN;
ALTER TABLE "shop_order" ADD CONSTRAINT "shop_order_code_status_e2c022b3_uniq" UNIQUE ("code", "status");
COMMIT;

-- Django: RenameModel
BEGIN;
ALTER TABLE "shop_tag" RENAME TO "shop_label";
SET CONSTRAINTS "shop_order_tags_tag_id_9a3f0a99_fk" IMMEDIATE; ALTER TABLE "shop_order_tags" DROP CONSTRAINT "shop_order_tags_tag_id_9a3f0a99_fk";
ALTER TABLE "shop_order_tags" RENAME COLUMN "tag_id" TO "label_id";
ALTER TABLE "shop_order_tags" ADD CONSTRAINT "shop_order_tags_label_id_91f5e697_fk_shop_label_id" FOREIGN KEY ("label_id") REFERENCES "shop_label" ("id") DEFERRABLE INITIALLY DEFERRED;
COMMIT;
INSERT INTO shop_label (label) VALUES (4);

-- Django: RemoveField and DeleteModel
BEGIN;
DROP TABLE "shop_order_tags" CASCADE;
SET CONSTRAINTS "shop_order_main_tag_id_acab100e_fk" IMMEDIATE; ALTER TABLE "shop_order" DROP CONSTRAINT "shop_order_main_tag_id_acab100e_fk";
ALTER TABLE "shop_order" DROP COLUMN "main_tag_id" CASCADE;
DROP TABLE "shop_label" CASCADE;
COMMIT;
