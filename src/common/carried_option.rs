//! Values that travel in DataFusion's options, which reach every rule and function, but that are no
//! settings.

/// Makes a type that implements `Clone` an extension of the options, without any key.
#[macro_export]
macro_rules! carried_option {
    ($value:ty, $prefix:literal) => {
        impl datafusion::common::config::ConfigExtension for $value {
            const PREFIX: &'static str = $prefix;
        }

        impl datafusion::common::config::ExtensionOptions for $value {
            fn as_any(&self) -> &dyn std::any::Any {
                self
            }

            fn as_any_mut(&mut self) -> &mut dyn std::any::Any {
                self
            }

            fn cloned(&self) -> Box<dyn datafusion::common::config::ExtensionOptions> {
                Box::new(self.clone())
            }

            fn set(&mut self, key: &str, _: &str) -> datafusion::common::Result<()> {
                datafusion::common::plan_err!("unknown setting `{key}`")
            }

            fn entries(&self) -> Vec<datafusion::common::config::ConfigEntry> {
                Vec::new()
            }
        }
    };
}
