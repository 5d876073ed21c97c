DROP TABLE IF EXISTS budget_uses;
