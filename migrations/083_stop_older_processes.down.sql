-- The step changed nothing.
SELECT 1;
