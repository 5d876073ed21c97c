-- Step 065 copied these rows to upstream_signs, and nothing has read them since.
DROP TABLE IF EXISTS upstream_rejections;
