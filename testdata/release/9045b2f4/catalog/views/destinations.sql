CREATE VIEW destinations AS SELECT size, label ->> 'to' AS city FROM parcels WHERE is_big(size);
